{{- /* Takes the root context, the certificate's name, its issuer (empty for the release's CA) and its hosts. */}}
{{- define "ottla.certificate" -}}
{{- $name := include "ottla.name" (first .) }}
{{- $role := index . 1 }}
{{- $isPrivate := has $role (list "internal" "etcd") }}
{{- $names := list }}
{{- $addresses := list }}
{{- range uniq (last .) }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "ottla.metadata" (list (first .) "tls" (printf "-%s" $role)) | nindent 2 }}
spec:
  secretName: {{ $name }}-{{ $role }}-tls
  issuerRef: {{ index . 2 | default (dict "name" (printf "%s-ca" $name)) | toJson }}
  {{- if or $isPrivate (not (index . 2)) }}
  commonName: ottla-{{ $role }}
  {{- end }}
  {{- range $field, $value := pick (first .).Values.tls "duration" "renewBefore" }}
  {{- if $value }}
  {{ $field }}: {{ quote $value }}
  {{- end }}
  {{- end }}
  usages: [digital signature, key encipherment, server auth{{ if $isPrivate }}, client auth{{ end }}]
  {{- with $names }}
  dnsNames:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $addresses }}
  ipAddresses: {{ toJson . }}
  {{- end }}
  privateKey: { encoding: PKCS8, rotationPolicy: Always }
  additionalOutputFormats: [{ type: CombinedPEM }]
{{- end }}

{{- if .Values.tls.enabled }}
{{- $name := include "ottla.name" . }}
{{- $domain := printf "%s.svc" .Release.Namespace }}
{{- $brokers := printf "*.%s-broker.%s" $name $domain }}
{{- $bootstrap := printf "%s.%s" $name $domain }}
{{- $clientHosts := list $brokers $name (printf "%s.%s" $name .Release.Namespace) $bootstrap (printf "%s.%s" $bootstrap (.Values.clusterDomain | default "cluster.local")) }}
{{- $all := list (list "internal" dict (list $brokers)) (list "client" .Values.tls.issuerRef $clientHosts) }}
{{- if .Values.external.enabled }}
{{- $hosts := list }}
{{- range .Values.external.brokers }}{{ $hosts = append $hosts .host }}{{ end }}
{{- $all = append $all (list "external" (.Values.external.issuerRef | default .Values.tls.issuerRef) $hosts) }}
{{- end }}
{{- if .Values.etcd.enabled }}
{{- /* etcd checks a peer's address against these names. A wildcard would need reverse lookups. */}}
{{- $hosts := list }}
{{- range until 3 }}{{ $hosts = append $hosts (include "ottla.host" (list $ "etcd" .)) }}{{ end }}
{{- $all = append $all (list "etcd" dict $hosts) }}
{{- end }}
{{- $certificates := list }}
{{- $needsCa := false }}
{{- range $all }}
{{- if not (include "ottla.existingSecret" (list $ (first .))) }}
{{- $certificates = append $certificates . }}
{{- $needsCa = or $needsCa (not (index . 1)) }}
{{- end }}
{{- end }}
{{- if $needsCa }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "ottla.metadata" (list . "tls" "-root") | nindent 2 }}
spec:
  selfSigned: {}
---
# A client certificate from this CA grants access to etcd and the INTERNAL listener, so the release shares its CA with nothing else.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "ottla.metadata" (list . "tls" "-ca") | nindent 2 }}
spec:
  secretName: {{ $name }}-ca
  issuerRef: { name: {{ $name }}-root }
  isCA: true
  commonName: {{ $name }}-ca
  duration: 87600h
  # A renewal keeps the key, so that old and new certificates trust each other.
  privateKey: { rotationPolicy: Never }
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "ottla.metadata" (list . "tls" "-ca") | nindent 2 }}
spec:
  ca: { secretName: {{ $name }}-ca }
{{- end }}
{{- range $certificates }}
---
{{ include "ottla.certificate" (prepend . $) }}
{{- end }}
{{- end }}
