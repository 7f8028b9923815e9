name: Feature
description: Ottla or its manual lacks something that you need.
labels: [enhancement]
body:
  - type: textarea
    id: task
    attributes:
      label: What are you trying to do?
      description: Describe the task, and how you do it today.
    validations:
      required: true
  - type: textarea
    id: proposal
    attributes:
      label: What would help?
      description: If Apache Kafka has the feature, name its KIP or setting.
