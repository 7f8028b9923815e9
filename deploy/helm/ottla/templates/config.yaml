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
