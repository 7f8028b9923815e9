name: tools
description: Installs the toolchains and libraries of other clients in a Debian container, so that no test has to skip one.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version: '1.26'
        cache: false
    - uses: azure/setup-helm@v4
      with:
        version: v4.2.0
    - shell: bash
      run: |
        sh tests/support/install-packages.sh default-jdk-headless iproute2 iptables junit5 libssl-dev maven python3-venv
        npm install --global bun@1.5 deno@2.9
        go -C tests/compat/foreign/go-franz mod download
        npm ci
        # Otherwise several tests would start Maven at once, each within its own timeout.
        sh scripts/node26 --eval "require('./tests/support/apache-kafka.ts').kafkaJars()"
