{{/* What the brokers' pods share with the pod that checks their settings before an upgrade. */}}

{{/* Kubernetes expands $(NAME) and $$ in commands and variables. This keeps a text as it is. */}}
{{- define "ottla.literal" -}}
{{ replace "$" "$$" . }}
{{- end }}

{{/*
The init container that writes the settings files. Its arguments make the settings part of the pod's revision. They do not list the pods, so
that a new pod restarts no other. Takes the root context, the source of POD_NAME and the resources.
*/}}
{{- define "ottla.settingsContainer" -}}
{{- $root := first . }}
{{- $v := $root.Values }}
{{- $slots := include "ottla.slots" $root | fromJsonArray }}
{{- $isPodRack := and (gt (len $slots) 1) (not $v.zones.enabled) (not (hasKey ($v.settings | default dict) "broker.rack")) }}
{{- $host := printf "$(POD_NAME).%s-broker.%s.svc" (include "ottla.name" $root) $root.Release.Namespace -}}
- name: settings
  {{- include "ottla.image" $root | nindent 2 }}
  {{- include "ottla.containerSecurity" $root | nindent 2 }}
  env:
    - name: POD_NAME
      {{- index . 1 | nindent 6 }}
    {{- if $v.tls.enabled }}
    - name: COMMAND_SETTINGS
      value: |-
        {{- include "ottla.commandProperties" $root | include "ottla.literal" | nindent 8 }}
    {{- end }}
  command:
    - sh
    - -c
    - |
      {{- $root.Files.Get "files/write-settings.sh" | trim | include "ottla.literal" | nindent 6 }}
    - write-settings
    - /mnt/ottla/release
    - /mnt/shared/config
    {{- range $slot := $slots }}
    {{- $addresses := list }}
    {{- if $v.external.enabled }}
    {{- range $v.external.brokers }}{{ $addresses = append $addresses (include "ottla.externalAddress" (list . $slot)) }}{{ end }}
    {{- end }}
    - $(POD_NAME){{ .suffix }}.properties
    - {{ int .id | quote }}
    - CLIENT://{{ $host }}:{{ add 9092 .port }},INTERNAL://{{ $host }}:{{ add 9091 .port }}
    - {{ join "," $addresses | quote }}
    - |-
      {{- if $isPodRack }}
      broker.rack=$(POD_NAME)
      {{- end }}
      {{- include "ottla.properties" (list $root $slot) | trim | include "ottla.literal" | nindent 6 }}
    {{- end }}
  resources: {{ toJson (last .) }}
  volumeMounts:
    - { name: ottla-release, mountPath: /mnt/ottla/release, readOnly: true }
    - { name: config, mountPath: /mnt/shared/config }
{{- end }}

{{/* A broker's variables, after POD_NAME and OTTLA_BOOTSTRAP. Takes the root context and a slot. */}}
{{- define "ottla.brokerEnv" -}}
{{- $root := first . }}
{{- $v := $root.Values -}}
- name: OTTLA_CONFIG
  value: /mnt/shared/config/$(POD_NAME){{ (last .).suffix }}.properties
- name: OTTLA_CONFIG_REQUIRED
  value: 'true'
- name: OTTLA_HTTP
  value: 0.0.0.0:{{ add 9644 (last .).metricsPort }}
{{- if $v.tls.enabled }}
- name: OTTLA_COMMAND_CONFIG
  value: /mnt/shared/config/command.properties
{{- end }}
{{- with ($v.postgresql).urlSecret }}
- name: METADATA_STORE
  valueFrom:
    secretKeyRef: { name: {{ quote .name }}, key: {{ quote .key }} }
{{- end }}
{{- with $v.sasl.consoleClientSecret }}
- name: CONSOLE_CLIENT_SECRET
  valueFrom:
    secretKeyRef: { name: {{ quote .name }}, key: {{ quote .key }} }
{{- end }}
{{- $needsStore := or $v.etcd.enabled $v.etcd.url }}
{{- with $v.extraEnv }}
{{ toYaml . }}
{{- range . }}{{ if eq .name "METADATA_STORE" }}{{ $needsStore = false }}{{ end }}{{ end }}
{{- end }}
{{- if $needsStore }}
{{- /* The manual's commands use this. It comes last, because the URL may refer to the other variables. */}}
{{- $url := get (include "ottla.ownedSettings" . | fromYaml) "metadata.store" | include "ottla.literal" }}
- name: METADATA_STORE
  value: {{ regexReplaceAll "\\$\\$\\{env:(\\w+)\\}" $url "$$(${1})" | quote }}
{{- end }}
{{- end }}

{{- define "ottla.brokerMounts" -}}
- { name: data, mountPath: /var/lib/kafka/data }
- { name: tmp, mountPath: /tmp }
- { name: config, mountPath: /mnt/shared/config, readOnly: true }
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "ottla.brokerVolumes" -}}
- name: tmp
  emptyDir: {}
- name: config
  emptyDir: {}
- name: ottla-release
  configMap: { name: {{ include "ottla.name" . }}-release, optional: true }
{{- if .Values.zones.enabled }}
- name: zone
  emptyDir: {}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}
