{{/*
The brokers' settings. CLIENT (9092) is for applications. INTERNAL (9091) is for brokers and the chart's own commands; with TLS it admits
only certificates of the release's CA, so that the chart needs no password. EXTERNAL (9094) is optional.
*/}}

{{- define "ottla.clientProtocol" -}}
{{ .Values.sasl.enabled | ternary "SASL_SSL" (.Values.tls.enabled | ternary "SSL" "PLAINTEXT") }}
{{- end }}

{{/* The settings that follow from the values, and that `settings` cannot override. Takes the root context and a slot. */}}
{{- define "ottla.ownedSettings" -}}
{{- $root := first . }}
{{- $slot := last . }}
{{- $v := $root.Values }}
{{- $client := include "ottla.clientProtocol" $root }}
# A volume's root may hold lost+found.
log.dirs: /var/lib/kafka/data/log{{ $slot.suffix }}
listeners: CLIENT://:{{ add 9092 $slot.port }},INTERNAL://:{{ add 9091 $slot.port }}{{ if $v.external.enabled }},EXTERNAL://:{{ add 9094 $slot.port }}{{ end }}
listener.security.protocol.map: CLIENT:{{ $client }},INTERNAL:{{ $v.tls.enabled | ternary "SSL" "PLAINTEXT" }},EXTERNAL:{{ $client }}
inter.broker.listener.name: INTERNAL
config.providers: directory,env
config.providers.directory.class: org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider
{{- if $v.etcd.enabled }}
{{- $members := list }}
{{- range until 3 }}{{ $members = append $members (printf "%s:2379" (include "ottla.host" (list $root "etcd" .))) }}{{ end }}
{{- if $v.tls.enabled }}
metadata.store: etcds://{{ join "," $members }}/ottla?ca=/mnt/tls/internal/ca.crt&cert=/mnt/tls/internal/tls.crt&key=/mnt/tls/internal/tls.key
{{- else }}
metadata.store: etcd://{{ join "," $members }}/ottla
{{- end }}
{{- else if $v.etcd.url }}
metadata.store: {{ quote $v.etcd.url }}
{{- else if ($v.postgresql).urlSecret }}
metadata.store: ${env:METADATA_STORE}
{{- end }}
{{- if $v.tls.enabled }}
{{- range $listener := include "ottla.certifiedListeners" $root | splitList " " }}
{{- range include "ottla.keystore" (list $root $listener) | splitList "\n" }}
listener.name.{{ $listener }}.{{ . }}
{{- end }}
{{- end }}
listener.name.internal.ssl.truststore.type: PEM
listener.name.internal.ssl.truststore.location: /mnt/tls/internal/ca.crt
listener.name.internal.ssl.client.auth: required
{{- end }}
{{- if $v.sasl.enabled }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: {{ prepend $v.sasl.superUsers "CN=ottla-internal" | join ";User:" | printf "User:%s" | quote }}
{{- end }}
{{- if $v.sasl.consoleClientSecret }}
console.oidc.client.secret: ${env:CONSOLE_CLIENT_SECRET}
{{- end }}
{{- if ($v.audit).enabled }}
audit.enable: true
audit.retention.ms: {{ mul $v.audit.retentionDays 86400000 | toString | quote }}
{{- end }}
{{- if $v.zones.enabled }}
broker.rack: ${directory:/mnt/zone:name}
{{- end }}
{{- end }}

{{/*
The default of min.insync.replicas. Existing topics inherit it, so a release keeps its first value. The charts up to 0.6.0 derived it from
the current size. A minimum of 1 is not written into the settings, where it would replace the automatic minimum of newer topics.
*/}}
{{- define "ottla.minInSync" -}}
{{- $set := include "ottla.installedSet" . | fromJson }}
{{- $brokers := dig "spec" "replicas" 0 $set | default .Values.brokers | int }}
{{- dig "metadata" "annotations" "ottla/min-in-sync" (ge $brokers 3 | ternary 2 1) $set }}
{{- end }}

{{/* The replication factor is explicit, because the broker's default depends on how many brokers have started so far. */}}
{{- define "ottla.defaultSettings" -}}
default.replication.factor: {{ min .Values.brokers 3 }}
{{- if eq (include "ottla.minInSync" .) "2" }}
min.insync.replicas: 2
{{- end }}
{{- if .Values.sasl.enabled }}
sasl.enabled.mechanisms: SCRAM-SHA-256,SCRAM-SHA-512
{{- end }}
{{- end }}

{{/*
The settings that are the same in all pods, as a properties file. Takes the root context and a slot. toJson writes a large number without an
exponent.
*/}}
{{- define "ottla.properties" -}}
{{- $settings := mergeOverwrite (include "ottla.defaultSettings" (first .) | fromYaml) (first .).Values.settings (include "ottla.ownedSettings" . | fromYaml) }}
{{- range $name, $value := $settings }}
{{ $name }}={{ kindIs "string" $value | ternary $value (toJson $value) | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}
{{- end }}
{{- end }}

{{/* The client settings of the `ottla` command, with TLS. */}}
{{- define "ottla.commandProperties" -}}
security.protocol=SSL
{{- if include "ottla.existingSecret" (list . "internal") }}
config.providers=directory
config.providers.directory.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
{{- end }}
{{ include "ottla.keystore" (list . "internal") | replace ": " "=" }}
ssl.truststore.type=PEM
ssl.truststore.location=/mnt/tls/internal/ca.crt
{{- end }}
