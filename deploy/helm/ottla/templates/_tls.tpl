{{/* Where each certificate comes from. The roles are internal, client, external and etcd. A list holds the root context and a role. */}}

{{/* The name of the user's Secret, or nothing if cert-manager issues the certificate. */}}
{{- define "ottla.existingSecret" -}}
{{- $values := (first .).Values }}
{{- $secrets := $values.tls.secrets | default dict }}
{{- $isLikeClient := and (eq (last .) "external") (not $values.external.issuerRef) }}
{{- get $secrets (last .) | default ($isLikeClient | ternary (get $secrets "client") "") }}
{{- end }}

{{- define "ottla.tlsSecret" -}}
{{ include "ottla.existingSecret" . | default (printf "%s-%s-tls" (include "ottla.name" (first .)) (last .)) | toYaml }}
{{- end }}

{{/* The settings of a keystore, in YAML. A broker reloads a keystore file, but reads the values of a provider only when it starts. */}}
{{- define "ottla.keystore" -}}
ssl.keystore.type: PEM
{{- if and (include "ottla.existingSecret" .) (not (first .).Values.tls.secrets.combinedPem) }}
ssl.keystore.key: ${directory:/mnt/tls/{{ last . }}:tls.key}
ssl.keystore.certificate.chain: ${directory:/mnt/tls/{{ last . }}:tls.crt}
{{- else }}
ssl.keystore.location: /mnt/tls/{{ last . }}/tls-combined.pem
{{- end }}
{{- end }}

{{- define "ottla.certifiedListeners" -}}
internal client{{ if .Values.external.enabled }} external{{ end }}
{{- end }}
