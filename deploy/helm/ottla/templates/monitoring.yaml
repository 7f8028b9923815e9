{{- if .Values.monitoring.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "ottla.metadata" (list . "monitoring" "" (dict "labels" .Values.monitoring.labels)) | nindent 2 }}
spec:
  # The alerts and the dashboard expect the job "ottla", which is this label's value unless nameOverride is set.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "ottla.selector" (list . "broker") | nindent 6 }}
  podMetricsEndpoints:
    {{- range include "ottla.slots" . | fromJsonArray }}
    - port: metrics{{ .suffix }}
      relabelings:
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance{{ with .suffix }}, replacement: '${1}{{ . }}'{{ end }} }
        {{- if $.Values.nameOverride }}
        - { action: replace, targetLabel: job, replacement: ottla }
        {{- end }}
    {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "ottla.metadata" (list . "monitoring" "" (dict "labels" .Values.monitoring.labels)) | nindent 2 }}
spec:
  {{- .Files.Get "files/alerts.yml" | trim | nindent 2 }}
{{- end }}
