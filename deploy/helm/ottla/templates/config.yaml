apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "ottla.metadata" (list . "broker" "-config") | nindent 2 }}
data:
  {{- range $id := until (int .Values.brokers) }}
  {{- $host := include "ottla.host" (list $ "broker" $id) }}
  {{ include "ottla.name" $ }}-broker-{{ $id }}.properties: |
    node.id={{ $id }}
    advertised.listeners=CLIENT://{{ $host }}:9092,INTERNAL://{{ $host }}:9091
    {{- if $.Values.external.enabled }},EXTERNAL://{{ include "ottla.externalAddress" (index $.Values.external.brokers $id) }}{{ end }}
    {{- include "ottla.properties" $ | trim | nindent 4 }}
  {{- end }}
  {{- if .Values.tls.enabled }}
  command.properties: |
    security.protocol=SSL
    ssl.keystore.type=PEM
    ssl.keystore.location=/mnt/tls/internal/tls-combined.pem
    ssl.truststore.type=PEM
    ssl.truststore.location=/mnt/tls/internal/ca.crt
  {{- end }}
  {{- if .Values.zones.enabled }}
  zone.mjs: |
    {{- .Files.Get "files/zone.mjs" | trim | nindent 4 }}
  {{- end }}
