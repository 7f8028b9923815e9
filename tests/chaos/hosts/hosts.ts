/**
 * Emulates hosts with network namespaces: a bridge with its own subnet, and one namespace per host with an interface on
 * that bridge. This process, including its clients, reaches the hosts from the bridge's address.
 *
 * Packets are dropped only by rules inside a host's namespace, so the machine's own network is unaffected. Cleanup
 * removes only the resources that this process created, whose names contain its pid, and runs no later than process
 * exit.
 */
import { spawnSync } from 'node:child_process'

const FIRST_HOST = 11
const SUBNETS = 250

export interface Host {
  readonly address: string
  /** The prefix that runs a command on this host. `ip` execs the command, so signals reach the command. */
  readonly wrapper: readonly string[]
}

/** A rule that drops packets on one host, in iptables-restore syntax. */
export type DropRule = string

export class Hosts implements Disposable {
  readonly all: readonly Host[]
  /** The address of this process on the hosts' network. */
  readonly clientAddress: string
  readonly #undo: string[][] = []

  readonly #remove = (): void => {
    for (const args of this.#undo.splice(0).reverse()) spawnSync('ip', args)
  }

  /** Whether this process may create namespaces and drop packets in them. */
  static areAvailable(): boolean {
    if (process.platform !== 'linux' || process.getuid?.() !== 0) return false
    try {
      using hosts = new Hosts(1)
      hosts.drop(0, ['-A INPUT -s 192.0.2.1 -j DROP'])
      return true
    } catch {
      return false
    }
  }

  constructor(count: number) {
    process.once('exit', this.#remove)
    try {
      const subnet = freeSubnet()
      this.clientAddress = `${subnet}.1`
      this.#makeBridge()
      this.all = Array.from({ length: count }, (_, i) => this.#makeHost(i, `${subnet}.${FIRST_HOST + i}`))
    } catch (error) {
      this[Symbol.dispose]()
      throw error
    }
  }

  /** Atomically adds drop rules to a host's existing rules. */
  drop(index: number, rules: readonly DropRule[]): void {
    const input = `*filter\n${rules.join('\n')}\nCOMMIT\n`
    run('ip', ['netns', 'exec', namespaceName(index), 'iptables-restore', '--noflush'], input)
  }

  /**
   * Counts the bytes, including packet headers, that the hosts exchange on connections to this port. `heal` stops the
   * count.
   */
  countTraffic(port: number): void {
    for (const [index, { address }] of this.all.entries()) {
      const others = this.all.filter((one) => one.address !== address)
      const ways = [`--dport ${port}`, `--sport ${port}`]
      const rules = others.flatMap((from) => ways.map((way) => `-A INPUT -s ${from.address} -p tcp ${way}`))
      this.drop(index, rules)
    }
  }

  /** The number of bytes exchanged since `countTraffic` was called. */
  get trafficBytes(): number {
    const counted = this.all.flatMap((_, index) => {
      const rules = run('ip', ['netns', 'exec', namespaceName(index), 'iptables-save', '--counters'])
      return Array.from(rules.matchAll(/^\[\d+:(\d+)\] -A INPUT/gm), ([, bytes]) => Number(bytes))
    })
    return counted.reduce((sum, bytes) => sum + bytes, 0)
  }

  /** Unplugs the host from the network, or plugs it in again. */
  setLink(index: number, state: 'up' | 'down'): void {
    run('ip', ['-n', namespaceName(index), 'link', 'set', 'eth0', state])
  }

  /** Removes all drop rules. */
  heal(index: number): void {
    run('ip', ['netns', 'exec', namespaceName(index), 'iptables', '-w', '-F'])
  }

  [Symbol.dispose](): void {
    process.off('exit', this.#remove)
    this.#remove()
  }

  #makeBridge(): void {
    const bridge = bridgeName()
    this.#make(['link', 'add', bridge, 'type', 'bridge'], ['link', 'del', bridge])
    run('ip', ['addr', 'add', `${this.clientAddress}/24`, 'dev', bridge])
    run('ip', ['link', 'set', bridge, 'up'])
  }

  #makeHost(index: number, address: string): Host {
    const name = namespaceName(index)
    const outside = `ov${process.pid}-${index}`
    this.#make(['netns', 'add', name], ['netns', 'del', name])
    this.#make(
      ['link', 'add', outside, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name],
      ['link', 'del', outside],
    )
    run('ip', ['link', 'set', outside, 'master', bridgeName(), 'up'])
    run('ip', ['-n', name, 'addr', 'add', `${address}/24`, 'dev', 'eth0'])
    for (const inside of ['lo', 'eth0']) run('ip', ['-n', name, 'link', 'set', inside, 'up'])
    return { address, wrapper: ['ip', 'netns', 'exec', name] }
  }

  #make(args: string[], undo: string[]): void {
    run('ip', args)
    this.#undo.push(undo)
  }
}

function bridgeName(): string {
  return `ob${process.pid}`
}

function namespaceName(index: number): string {
  return `ottla-${process.pid}-${index}`
}

/** Returns the first three octets of an unused subnet. */
function freeSubnet(): string {
  const used = run('ip', ['-4', '-o', 'addr'])
  for (let i = 0; i < SUBNETS; i++) {
    const subnet = `10.77.${(process.pid + i) % SUBNETS}`
    if (!used.includes(` ${subnet}.`)) return subnet
  }
  throw new Error('Cannot create hosts: every subnet of 10.77 is in use')
}

function run(command: string, args: readonly string[], input = ''): string {
  const { status, stdout, stderr, error } = spawnSync(command, args, { input, encoding: 'utf8' })
  if (error !== undefined) throw error
  if (status !== 0) throw new Error(`"${command} ${args.join(' ')}" exited with ${status}: ${stderr}`)
  return stdout
}
