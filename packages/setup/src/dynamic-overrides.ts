/** Finds the dynamic settings of the running brokers that would make a change of the hosts' files ineffective. */
import { BROKER_KEYS, brokerSynonyms, isDynamic } from '@ottla/config'
import { tlsOf } from './certificates.ts'
import { adminOf, type HostFile, PORTS } from './host-file.ts'
import type { AskBroker } from './machine.ts'

/** Returns notes for the operator. It asks no broker unless one of the settings in `names` can be overridden. */
export async function overrideNotes(
  files: readonly HostFile[],
  { names, askBroker }: { readonly names: readonly string[]; readonly askBroker: AskBroker },
): Promise<string[]> {
  const overriding = new Set(names.flatMap(brokerSynonyms).filter(canBeDynamic))
  if (overriding.size === 0) return []
  const answers = await Promise.all(
    files.map(({ cluster, host, listener }) => {
      const address = host.outside ?? { name: host.name, port: PORTS.clients }
      const how = { login: adminOf(cluster), tls: { ...tlsOf(listener), identity: null }, withSettings: true }
      return askBroker(`${address.name}:${address.port}`, how)
    }),
  )
  const views = answers.filter((answer) => answer.type === 'answered')
  if (views.length === 0)
    return [
      `No broker answers, so a dynamic setting may override ${[...overriding].join(', ')}. See: ottla broker describe`,
    ]
  const found = views.flatMap(({ overrides }) => overrides).filter(({ name }) => overriding.has(name))
  const notes = found.map(({ name, value, nodeId }) => {
    const [whose, argument] = nodeId === null ? ['all brokers', ''] : [`broker ${nodeId}`, ` ${nodeId}`]
    return `The dynamic setting ${name}=${value} of ${whose} overrides the files. To remove it, run after the restart: ottla broker alter${argument} --unset ${name}`
  })
  return [...new Set(notes)]
}

function canBeDynamic(name: string): boolean {
  const key = BROKER_KEYS.get(name)
  return key !== undefined && key.updateMode !== 'read-only' && isDynamic(key)
}
