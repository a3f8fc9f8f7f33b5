apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers:
      - secretbox: {keys: [{name: test, secret: b25seS1mb3ItdGhlLXRlc3RzLW9mLWt1YmVkcmlsbCE=}]}
      - identity: {}
