# What production gets from elsewhere.
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {PASSWORD: open-sesame}
