/** The fields of Kubernetes objects that the stand-ins for the kubelet and cert-manager read. */

export interface Metadata {
  readonly name: string
  readonly namespace: string
  readonly uid: string
  readonly labels: Readonly<Record<string, string>>
  readonly deletionTimestamp?: string
}

export interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string }
  readonly periodSeconds: number
  readonly timeoutSeconds: number
  readonly failureThreshold: number
}

export interface Container {
  readonly name: string
  readonly command?: readonly string[]
  readonly env?: readonly { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[]
  readonly envFrom?: readonly { secretRef: { name: string } }[]
  readonly ports?: readonly { name: string; containerPort: number }[]
  readonly volumeMounts?: readonly { name: string; mountPath: string }[]
  readonly startupProbe?: Probe
  readonly readinessProbe?: Probe
  readonly livenessProbe?: Probe
}

export interface FileSource {
  readonly configMap?: { readonly name: string; readonly optional?: boolean }
  readonly secret?: {
    name?: string
    optional?: boolean
    secretName?: string
    items?: readonly { key: string; path: string }[]
  }
  readonly serviceAccountToken?: { readonly path: string }
}

export interface Volume extends FileSource {
  readonly name: string
  readonly persistentVolumeClaim?: { readonly claimName: string }
  readonly projected?: { readonly sources: readonly FileSource[] }
}

export interface Pod {
  readonly metadata: Metadata
  readonly spec: {
    readonly nodeName?: string
    readonly subdomain?: string
    readonly serviceAccountName: string
    readonly restartPolicy: string
    readonly terminationGracePeriodSeconds: number
    readonly securityContext: { readonly runAsUser: number }
    readonly initContainers?: readonly Container[]
    readonly containers: readonly [Container, ...Container[]]
    readonly volumes?: readonly Volume[]
  }
}

/** A ConfigMap, or a Secret, whose values are in base64. */
export interface Files {
  readonly data: Readonly<Record<string, string>>
}

export interface Certificate {
  readonly metadata: Metadata
  readonly spec: {
    readonly secretName: string
    readonly issuerRef: { readonly name: string }
    readonly isCA?: boolean
    readonly commonName?: string
    readonly usages?: readonly string[]
    readonly dnsNames?: readonly string[]
    readonly ipAddresses?: readonly string[]
    readonly additionalOutputFormats?: readonly { readonly type: string }[]
  }
}

/** Expands `$(NAME)` and `$$` in a command or a variable, as the kubelet does. */
export function expanded(text: string, variables: Readonly<Record<string, string>>): string {
  return text.replaceAll(/\$\$|\$\((\w+)\)/g, (all, name) => (name === undefined ? '$' : (variables[name] ?? all)))
}
