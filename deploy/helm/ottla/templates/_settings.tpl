{{/*
The brokers' settings. CLIENT (9092) is for applications. INTERNAL (9091) is for brokers and the chart's own commands; with TLS it admits
only certificates of the release's CA, so that the chart needs no password. EXTERNAL (9094) is optional.
*/}}

{{- define "ottla.clientProtocol" -}}
{{ .Values.sasl.enabled | ternary "SASL_SSL" (.Values.tls.enabled | ternary "SSL" "PLAINTEXT") }}
{{- end }}

{{/* Takes an entry of external.brokers. */}}
{{- define "ottla.externalAddress" -}}
{{ contains ":" .host | ternary (printf "[%s]" .host) .host }}:{{ .port | default 9094 | int }}
{{- end }}

{{/* The settings that follow from the values, and that `settings` cannot override. */}}
{{- define "ottla.ownedSettings" -}}
{{- $v := .Values }}
{{- $client := include "ottla.clientProtocol" . }}
# A volume's root may hold lost+found.
log.dirs: /var/lib/kafka/data/log
listeners: CLIENT://:9092,INTERNAL://:9091{{ if $v.external.enabled }},EXTERNAL://:9094{{ end }}
listener.security.protocol.map: CLIENT:{{ $client }},INTERNAL:{{ $v.tls.enabled | ternary "SSL" "PLAINTEXT" }},EXTERNAL:{{ $client }}
inter.broker.listener.name: INTERNAL
config.providers: directory,env
config.providers.directory.class: org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider
{{- if $v.etcd.enabled }}
{{- $members := list }}
{{- range until 3 }}{{ $members = append $members (printf "%s:2379" (include "ottla.host" (list $ "etcd" .))) }}{{ end }}
{{- if $v.tls.enabled }}
metadata.store: etcds://{{ join "," $members }}/ottla?ca=/mnt/tls/internal/ca.crt&cert=/mnt/tls/internal/tls.crt&key=/mnt/tls/internal/tls.key
{{- else }}
metadata.store: etcd://{{ join "," $members }}/ottla
{{- end }}
{{- else if $v.etcd.url }}
metadata.store: {{ quote $v.etcd.url }}
{{- end }}
{{- if $v.tls.enabled }}
{{- range include "ottla.certifiedListeners" . | splitList " " }}
listener.name.{{ . }}.ssl.keystore.type: PEM
listener.name.{{ . }}.ssl.keystore.location: /mnt/tls/{{ . }}/tls-combined.pem
{{- end }}
listener.name.internal.ssl.truststore.type: PEM
listener.name.internal.ssl.truststore.location: /mnt/tls/internal/ca.crt
listener.name.internal.ssl.client.auth: required
{{- end }}
{{- if $v.sasl.enabled }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: {{ prepend $v.sasl.superUsers "CN=ottla-internal" | join ";User:" | printf "User:%s" | quote }}
{{- end }}
{{- if $v.zones.enabled }}
broker.rack: ${directory:/mnt/zone:name}
{{- end }}
{{- end }}

{{- define "ottla.certifiedListeners" -}}
internal client{{ if .Values.external.enabled }} external{{ end }}
{{- end }}

{{/* The replication factor is explicit, because the broker's default depends on how many brokers have started so far. */}}
{{- define "ottla.defaultSettings" -}}
default.replication.factor: {{ min .Values.brokers 3 }}
min.insync.replicas: {{ ge (int .Values.brokers) 3 | ternary 2 1 }}
{{- if .Values.sasl.enabled }}
sasl.enabled.mechanisms: SCRAM-SHA-256,SCRAM-SHA-512
{{- end }}
{{- end }}

{{/* The settings that all brokers share, as a properties file. toJson writes a large number without an exponent. */}}
{{- define "ottla.properties" -}}
{{- $settings := mergeOverwrite (include "ottla.defaultSettings" . | fromYaml) .Values.settings (include "ottla.ownedSettings" . | fromYaml) }}
{{- range $name, $value := $settings }}
{{ $name }}={{ kindIs "string" $value | ternary $value (toJson $value) | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}
{{- end }}
{{- end }}
