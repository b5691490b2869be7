apiVersion: v2
name: stratalog
description: A cloud-tiered distributed log that speaks the Apache Kafka protocol
version: 0.5.0
appVersion: 0.5.0
kubeVersion: '>=1.30.0-0'
