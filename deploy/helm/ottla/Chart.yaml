apiVersion: v2
name: ottla
description: Ottla, a Kafka-compatible broker, alone or as a cluster with etcd
type: application
version: 1.0.0-rc.1
appVersion: 1.0.0-rc.1
kubeVersion: '>=1.27.0-0'
keywords: [kafka, streaming, queue]
