// Copies the zone label of this pod's node into a file, because the downward API does not expose a node's labels.
import { readFileSync, writeFileSync } from 'node:fs'

const [label, tokenFile, zoneFile] = process.argv.slice(2)
const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port, NODE_NAME: node } = process.env
const response = await fetch(`https://${host.includes(':') ? `[${host}]` : host}:${port}/api/v1/nodes/${node}`, {
  headers: { authorization: `Bearer ${readFileSync(tokenFile, 'utf8')}` },
  signal: AbortSignal.timeout(30_000),
})
if (!response.ok) throw new Error(`Cannot read node ${node}: ${response.status} ${await response.text()}`)
const zone = (await response.json()).metadata.labels?.[label]
if (!zone) throw new Error(`Cannot set broker.rack: node ${node} has no label ${label}`)
writeFileSync(zoneFile, zone)
