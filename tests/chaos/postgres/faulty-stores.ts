/** The same faults for one etcd member and for a PostgreSQL primary, so that their effects can be compared. */
import { cpSync, rmSync } from 'node:fs'
import type { EtcdMember } from '../../support/etcd-process.ts'
import { PostgresServer, ROLE } from '../../support/postgres-process.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { TcpProxy } from '../etcd/tcp-proxy.ts'
import type { ClusterFiles } from '../secured/cluster-files.ts'

export interface FaultyStore {
  /** The value of a broker's `metadata.store`. */
  urlOf(id: number): string
  restart(): Promise<void>
  /** Kills the store, and starts it again. */
  kill(): Promise<void>
  pause(): void
  resume(): void
  /**
   * Runs `change`, and then replaces the store by one that lacks everything that was committed meanwhile. Works once.
   */
  lose(change: () => Promise<void>): Promise<void>
}

export function faultyEtcd(etcd: EtcdMember, urlOf: (id: number) => string): FaultyStore {
  return {
    urlOf,
    async restart() {
      await etcd.kill('SIGTERM')
      await etcd.restart()
    },
    kill: () => etcd.restart(),
    pause: () => etcd.pause(),
    resume: () => etcd.resume(),
    async lose(change) {
      using snapshot = new TempDirectory('etcd-snapshot')
      etcd.pause()
      cpSync(etcd.dataDirectory, snapshot.path, { recursive: true })
      etcd.resume()
      await change()
      await etcd.kill()
      rmSync(etcd.dataDirectory, { recursive: true })
      cpSync(snapshot.path, etcd.dataDirectory, { recursive: true })
      await etcd.restart()
    },
  }
}

/** Starts a primary and a standby with TLS. They use etcd's certificate. */
export async function faultyPostgres(files: ClusterFiles, stack: AsyncDisposableStack): Promise<FaultyStore> {
  let primary = stack.use(
    await PostgresServer.start({ fsync: true, tls: { ...files.keyOf('etcd'), ca: files.trustStore } }),
  )
  const schema = await primary.createSchema()
  const link = stack.use(await TcpProxy.to(primary.port))
  const standby = stack.use(await primary.startStandby(link.port))
  const tls = `sslmode=verify-full&sslrootcert=${files.trustStore}`
  const password = `password-file=${files.write('postgres-password', ROLE.password)}`
  const url = `postgres://${ROLE.user}@${primary.address},${standby.address}/postgres?schema=${schema}&${tls}&${password}`
  return {
    urlOf: () => url,
    restart: () => primary.stop().then(() => primary.launch()),
    kill: () => primary.kill().then(() => primary.launch()),
    pause: () => primary.pause(),
    resume: () => primary.resume(),
    async lose(change) {
      await standby.caughtUpWith(primary)
      link.disconnect()
      await change()
      await primary.crash()
      await standby.promote()
      primary = standby
    },
  }
}
