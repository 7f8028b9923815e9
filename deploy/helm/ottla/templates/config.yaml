# The installed size, with which the next upgrade is compared. The brokers' settings are in their pod template.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "ottla.metadata" (list . "broker" "-release") | nindent 2 }}
data:
  brokers: {{ int .Values.brokers | quote }}
  brokersPerPod: {{ include "ottla.brokersPerPod" . | quote }}
  minInSync: {{ include "ottla.minInSync" . | quote }}
  {{- if .Values.tls.enabled }}
  command.properties: |
    {{- include "ottla.commandProperties" . | nindent 4 }}
  {{- end }}
  {{- if .Values.zones.enabled }}
  zone.mjs: |
    {{- .Files.Get "files/zone.mjs" | trim | nindent 4 }}
  {{- end }}
{{- /* The pods of the charts up to 0.6.0 read their settings from this ConfigMap, so it stays unchanged while such a pod may exist. */}}
{{- $set := include "ottla.installedSet" . | fromJson }}
{{- if and $set (or (not (dig "metadata" "annotations" "ottla/min-in-sync" "" $set)) (ne ($set.status).currentRevision ($set.status).updateRevision)) }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-config" (include "ottla.name" .)) }}
{{- if hasKey (.data | default dict) (printf "%s-0.properties" $set.metadata.name) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "ottla.metadata" (list $ "broker" "-config") | nindent 2 }}
data: {{ toJson .data }}
{{- end }}
{{- end }}
{{- end }}
