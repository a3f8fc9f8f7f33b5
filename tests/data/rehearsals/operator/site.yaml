apiVersion: shop.example/v1
kind: Site
metadata: {name: blog}
