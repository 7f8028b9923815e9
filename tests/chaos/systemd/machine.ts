/**
 * A machine with a real systemd, in namespaces and a root of its own (boot.sh). Its disposal is a power failure that
 * also loses its disks.
 */
import { randomUUID } from 'node:crypto'
import { globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { Child } from '../../support/child.ts'
import { succeed } from '../../support/processes.ts'
import type { Host } from '../hosts/hosts.ts'

/** The limit of one block of commands, such as a rolling restart. */
export const SCRIPT_MS_MAX = 300_000
const ENVIRONMENT = [
  'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin HOME=/root DEBIAN_FRONTEND=noninteractive',
  'npm_config_userconfig=/mnt/npmrc',
].join(' ')

export interface MachinePlace {
  readonly host: Host
  /** Gets a directory for each machine, in which the script `enter` runs a command on it. */
  readonly directory: string
  /** The directory of the packages, which the machine sees at /mnt. */
  readonly packages: string
  readonly cgroup: string
}

export class Machine implements AsyncDisposable {
  readonly name: string
  readonly #directory: string
  readonly #child: Child
  #initPid = 0

  static async boot(name: string, place: MachinePlace): Promise<Machine> {
    const machine = new Machine(name, place)
    const child = machine.#child
    await child.untilPrinted(/booting/)
    machine.#initPid = Number((await succeed('pgrep', ['--parent', `${child.pid}`])).output)
    const enter = `exec nsenter --target ${machine.#initPid} --all env -i -C /root ${ENVIRONMENT} bash -ec "$*"`
    writeFileSync(`${machine.#directory}/enter`, `#!/bin/sh\n${enter}\n`, { mode: 0o755 })
    await child.until('systemd', () => machine.run('systemctl is-active multi-user.target').then(Boolean, () => false))
    await machine.run('ln -s /mnt/ottla[-_]* .')
    return machine
  }

  private constructor(name: string, { host, directory, packages, cgroup }: MachinePlace) {
    this.name = name
    this.#directory = `${directory}/${name}`
    const own = `${cgroup}/${randomUUID()}`
    for (const path of [own, `${this.#directory}/root`, `${this.#directory}/log`]) mkdirSync(path, { recursive: true })
    this.#child = new Child([
      ...['sh', '-ec', 'echo $$ > "$0/cgroup.procs"; exec "$@"', own, ...host.wrapper],
      ...['unshare', '--cgroup', '--mount', '--uts', '--ipc', '--pid', '--kill-child'],
      ...['bash', `${import.meta.dirname}/boot.sh`, this.#directory, name, packages],
    ])
  }

  /** Runs a script as root, and returns its output. */
  async run(script: string, input?: string): Promise<string> {
    return `${(await succeed(`${this.#directory}/enter`, [script], { input, timeoutMs: SCRIPT_MS_MAX })).output}`
  }

  /** An existing file keeps its owner and mode. */
  async write(path: string, text: string): Promise<void> {
    await this.run(`mkdir -p "$(dirname ${path})"; cat > ${path}`, text)
  }

  /** Mounts an empty file system, with the directory that ext4 would have. */
  async mountDisk(path: string): Promise<void> {
    await this.run(`mkdir -p ${path}; mount -t tmpfs -o mode=755 tmpfs ${path}; mkdir -m 700 ${path}/lost+found`)
  }

  /** The last warnings and errors of its services. */
  get logTail(): string[] {
    return globSync(`${this.#directory}/log/{etcd,ottla}.log`).flatMap((path) =>
      readFileSync(path, 'utf8')
        .trimEnd()
        .split('\n')
        .filter((line) => !/"level":"info"| [INW] \| |INFO|WARNING/.test(line))
        .slice(-8),
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#child.isRunning) process.kill(this.#initPid, 'SIGKILL')
    await this.#child.exited
  }
}
