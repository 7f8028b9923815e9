apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "ottla.metadata" (list . "broker" "-config") | nindent 2 }}
data:
  {{- $slots := include "ottla.slots" . | fromJsonArray }}
  {{- $isPodRack := and (gt (len $slots) 1) (not .Values.zones.enabled) (not (hasKey (.Values.settings | default dict) "broker.rack")) }}
  {{- range $ordinal := until (int .Values.brokers) }}
  {{- $host := include "ottla.host" (list $ "broker" $ordinal) }}
  {{- $pod := printf "%s-broker-%d" (include "ottla.name" $) $ordinal }}
  {{- range $slot := $slots }}
  {{ $pod }}{{ $slot.suffix }}.properties: |
    node.id={{ add $ordinal $slot.id }}
    advertised.listeners=CLIENT://{{ $host }}:{{ add 9092 $slot.port }},INTERNAL://{{ $host }}:{{ add 9091 $slot.port }}
    {{- if $.Values.external.enabled }},EXTERNAL://{{ include "ottla.externalAddress" (list (index $.Values.external.brokers $ordinal) $slot) }}{{ end }}
    {{- if $isPodRack }}
    broker.rack={{ $pod }}
    {{- end }}
    {{- include "ottla.properties" (list $ $slot) | trim | nindent 4 }}
  {{- end }}
  {{- end }}
  {{- if .Values.tls.enabled }}
  command.properties: |
    security.protocol=SSL
    {{- if include "ottla.existingSecret" (list . "internal") }}
    config.providers=directory
    config.providers.directory.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
    {{- end }}
    {{- include "ottla.keystore" (list . "internal") | replace ": " "=" | nindent 4 }}
    ssl.truststore.type=PEM
    ssl.truststore.location=/mnt/tls/internal/ca.crt
  {{- end }}
  {{- if .Values.zones.enabled }}
  zone.mjs: |
    {{- .Files.Get "files/zone.mjs" | trim | nindent 4 }}
  {{- end }}
