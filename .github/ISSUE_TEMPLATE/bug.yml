name: Bug
description: Ottla does something wrong, or differs from Apache Kafka or from an earlier release.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        First check `docs/reference/known-issues.md`. Report a vulnerability privately, on the **Security** tab.
        **Do not attach a data directory**: it contains records and credentials. If records are lost, copy it before you repair anything.
  - type: textarea
    id: problem
    attributes:
      label: What did you expect, and what happened?
      description: If Apache Kafka or an earlier release behaves differently, name its version.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce it
      description: Ideally commands against `ottla start --memory`, or a test with an embedded broker.
  - type: input
    id: versions
    attributes:
      label: Versions
      description: Those of Ottla (`ottla --version`), Node, the operating system and the client library.
    validations:
      required: true
  - type: textarea
    id: cluster
    attributes:
      label: Cluster and settings
      description: The metadata store, the client's settings without passwords, and the output of `ottla top --once` and `ottla broker describe ID`.
      render: text
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: Whole lines, from a minute before the problem. They name topics, users and addresses, so read them first.
      render: text
