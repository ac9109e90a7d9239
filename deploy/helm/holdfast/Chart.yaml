apiVersion: v2
name: holdfast
description: A Raft-replicated, end-to-end encrypted store for digital-identity wallets, across several zones
version: 0.1.5
appVersion: 0.1.5
# For the sleep action of preStop: the image has no shell.
kubeVersion: ">= 1.30.0-0"
