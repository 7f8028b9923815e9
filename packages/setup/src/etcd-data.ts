/** Reads what this host's member of etcd has on the disk: its settings, which the operator may have edited, and its data. */
import type { Machine } from './machine.ts'
import { ETCD_DATA, ETCD_SETTINGS } from './system-files.ts'

/** As for systemd, the last line counts, and spaces and quotes around the value do not. */
export function etcdSetting(machine: Machine, name: string): string | undefined {
  const lines = machine.read(ETCD_SETTINGS)?.matchAll(new RegExp(`^ *${name} *= *(["']?)(.*?)\\1 *$`, 'gm'))
  return lines?.toArray().at(-1)?.[2]
}

export function etcdDataOf(machine: Machine): string {
  return etcdSetting(machine, 'ETCD_DATA_DIR') ?? ETCD_DATA
}

/** As for etcd itself, the write-ahead log decides. */
export function hasEtcdData(machine: Machine): boolean {
  return machine.list(`${etcdDataOf(machine)}/member/wal`).some((name) => name.endsWith('.wal'))
}
