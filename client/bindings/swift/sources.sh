#!/usr/bin/env bash
# Arranges the files that UniFFI has generated in a directory as a Swift package: sources.sh DIRECTORY
set -euo pipefail
cd "$1"
mkdir -p Sources/Holdfast Sources/holdfastFFI
cp holdfast.swift Sources/Holdfast/
cp holdfastFFI.h Sources/holdfastFFI/
cp holdfastFFI.modulemap Sources/holdfastFFI/module.modulemap
