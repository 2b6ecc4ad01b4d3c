apiVersion: v2
name: synod
description: A cluster of synod nodes, or of any application that is built on synod
version: 0.5.0
kubeVersion: ">=1.30.0-0"
