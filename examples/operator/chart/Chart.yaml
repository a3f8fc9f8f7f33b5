apiVersion: v2
name: mirror
version: 0.1.0
