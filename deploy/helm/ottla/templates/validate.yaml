{{- /* Rejects the combinations of values that values.schema.json cannot explain. Helm renders files in reverse order of their names, so this one is first. */}}
{{- $v := .Values }}
{{- $name := include "ottla.name" . }}
{{- if or (gt (len $name) 40) (not (regexMatch "^[a-z][-a-z0-9]*$" $name)) }}
  {{- fail (printf "Cannot name Services and pods after %q: use a release name that starts with a letter, has no dot, and is at most 34 characters long" $name) }}
{{- end }}
{{- if and $v.etcd.enabled $v.etcd.url }}
  {{- fail "Set either etcd.enabled or etcd.url" }}
{{- end }}
{{- if and (gt (int $v.brokers) 1) (not (or $v.etcd.enabled $v.etcd.url)) }}
  {{- fail "Several brokers need a metadata store: set etcd.enabled=true or etcd.url" }}
{{- end }}
{{- if and (or $v.sasl.enabled $v.tls.issuerRef $v.external.issuerRef) (not $v.tls.enabled) }}
  {{- fail "sasl.enabled and issuerRef need tls.enabled=true" }}
{{- end }}
{{- if and (or $v.apply.users $v.apply.acls $v.sasl.superUsers) (not $v.sasl.enabled) }}
  {{- fail "Users and ACLs need sasl.enabled=true" }}
{{- end }}
{{- range $v.apply.prune }}
  {{- $section := eq . "settings" | ternary "topics" . }}
  {{- if not (hasKey $v.apply $section) }}
    {{- fail (printf "Cannot prune %s: apply.%s is not set" . $section) }}
  {{- end }}
{{- end }}
{{- if $v.external.enabled }}
  {{- if not (or $v.sasl.enabled $v.external.allowAnonymous) }}
    {{- fail "An external listener would admit everybody: set sasl.enabled=true, or external.allowAnonymous=true" }}
  {{- end }}
  {{- if lt (len $v.external.brokers) (int $v.brokers) }}
    {{- fail (printf "external.brokers needs an address for each of the %d brokers" (int $v.brokers)) }}
  {{- end }}
  {{- $addresses := list }}
  {{- range $v.external.brokers }}
    {{- if and (eq $v.external.type "NodePort") (not .port) }}
      {{- fail "With NodePort, each entry of external.brokers needs a port" }}
    {{- end }}
    {{- $addresses = append $addresses (include "ottla.externalAddress" .) }}
  {{- end }}
  {{- if ne (len (uniq $addresses)) (len $addresses) }}
    {{- fail "Each entry of external.brokers needs its own host or port" }}
  {{- end }}
{{- end }}
{{- $owned := include "ottla.ownedSettings" . | fromYaml }}
{{- range $setting, $_ := $v.settings }}
  {{- if or (hasKey $owned $setting) (has $setting (list "node.id" "broker.id" "advertised.listeners" "log.dir" "metadata.store")) }}
    {{- fail (printf "Cannot use settings.%s: the chart derives it from its other values" $setting) }}
  {{- end }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-broker" $name) }}
  {{- $installed := dig "metadata" "annotations" "ottla/layout" "" . }}
  {{- if ne $installed (include "ottla.layout" $) }}
    {{- fail (printf "Cannot change the metadata store or TLS of a running release (%s): install a second release, and migrate the topics" $installed) }}
  {{- end }}
{{- end }}
