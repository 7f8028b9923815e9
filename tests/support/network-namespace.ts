/**
 * A network namespace that has only a loopback interface, so that a test can bind wildcard addresses and fixed ports.
 */
import { spawnSync } from 'node:child_process'
import { Child } from './child.ts'
import { type Finished, type RunOptions, succeed } from './processes.ts'

const UNSHARE = ['--net', '--mount']

export class NetworkNamespace implements Disposable {
  /** The prefix that runs a command in the namespace. `nsenter` execs the command, so signals reach the command. */
  readonly wrapper: readonly string[]
  readonly #holder: Child

  private constructor(holder: Child) {
    this.#holder = holder
    this.wrapper = ['nsenter', `--target=${holder.pid}`, ...UNSHARE, '--wd']
  }

  /**
   * Options for `test`: empty if this process may create a namespace with IPv6, and otherwise `skip` with the reason.
   */
  static needed(): { skip?: string } {
    const { status } = spawnSync('unshare', [...UNSHARE, 'ip', '-6', 'address', 'add', 'fd00::1', 'dev', 'lo'])
    return status === 0 ? {} : { skip: 'needs root, iproute2, IPv6 and network namespaces' }
  }

  /**
   * Runs the shell commands in the new namespace, which also has its own mounts. It lasts no longer than this process.
   */
  static async create(...commands: readonly string[]): Promise<NetworkNamespace> {
    const script = ['ip link set lo up', ...commands, 'echo ready', 'exec cat'].join(' && ')
    const holder = new Child(['unshare', ...UNSHARE, 'sh', '-c', script], { stdin: 'pipe' })
    await holder.untilPrinted(/^ready$/m)
    return new NetworkNamespace(holder)
  }

  async succeed(command: readonly string[], options: RunOptions = {}): Promise<Finished> {
    return await succeed(this.wrapper[0]!, [...this.wrapper.slice(1), ...command], options)
  }

  [Symbol.dispose](): void {
    this.#holder.signal('SIGKILL')
  }
}
