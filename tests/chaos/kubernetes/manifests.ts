/** Generates the plain manifests in deploy/kubernetes from the chart: `npm run record -- chart-manifests`. */
import { writeFileSync } from 'node:fs'
import { REPOSITORY, succeed } from '../../support/processes.ts'
import { CHART, THREE_BROKERS } from './release.ts'

const HEADER =
  '# Generated from deploy/helm/ottla by "npm run record -- chart-manifests". See docs/operate/kubernetes.md.\n'
const VARIANTS = { 'one-broker': ['ottla-single'], 'three-brokers': ['ottla-cluster', THREE_BROKERS] }

/** Returns the text of each file by its path. */
export async function manifests(): Promise<Map<string, string>> {
  const files = new Map<string, string>()
  for (const [name, [release, ...values]] of Object.entries(VARIANTS)) {
    const { output } = await succeed('helm', [
      'template',
      release!,
      CHART,
      '--namespace=ottla',
      '--no-hooks',
      ...values,
    ])
    const text = output.toString().replaceAll(/^(# Source: .*| *)\n/gm, '')
    files.set(`${REPOSITORY}deploy/kubernetes/${name}.yaml`, HEADER + text)
  }
  return files
}

if (import.meta.main) for (const [path, text] of await manifests()) writeFileSync(path, text)
