apiVersion: v2
name: stratalog-operator
description: Runs Stratalog clusters, topics and users from custom resources
version: 0.5.0
appVersion: 0.5.0
kubeVersion: '>=1.30.0-0'
