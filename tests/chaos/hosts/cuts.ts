/** The single cuts among three hosts, and when a client fares clearly worse under one than on Apache Kafka. Pure. */
import type { DropRule } from './hosts.ts'
import { BROKER_PORT } from './network-partitions.ts'

/** Apache Kafka's controllers have a port of their own. */
export const CONTROLLER_PORT = 9093
export const CUT_MS = 60_000
/** A follower leaves the ISR after 30 to 45 s, depending on when its leader checks. */
const ISR_CHECK_MS = 15_000
/** Progress must resume during the cut, even if Kafka's does not. */
const PAUSE_MS_MAX = 50_000
const MORE_DUPLICATES_MAX = 5

/** The hosts `a` and `b` differ in nothing, so a cut needs no mirror image. */
export type Role = 'controller' | 'a' | 'b'

export interface Cut {
  readonly name: string
  /** The packets that each host drops, given the addresses of all. */
  readonly rules: (addresses: Readonly<Record<Role, string>>) => Partial<Record<Role, DropRule[]>>
}

export const CUTS: readonly Cut[] = [
  { name: 'the controller and a broker lose each other', rules: ({ controller }) => ({ a: link(controller) }) },
  { name: 'two brokers lose each other', rules: ({ b }) => ({ a: link(b) }) },
  { name: 'a broker cannot connect to the controller', rules: ({ controller }) => ({ a: opened(controller) }) },
  { name: 'the controller cannot connect to a broker', rules: ({ a }) => ({ controller: opened(a) }) },
  { name: 'a broker cannot connect to another', rules: ({ b }) => ({ a: opened(b) }) },
  { name: 'a broker can open no connection', rules: ({ controller, b }) => ({ a: [controller, b].flatMap(opened) }) },
]

/** All packets between this host and the other, including those of etcd. */
function link(other: string): DropRule[] {
  return [`-A INPUT -s ${other} -j DROP`, `-A OUTPUT -d ${other} -j DROP`]
}

/** The connections that this host opens to the other's broker, or has opened. */
function opened(other: string): DropRule[] {
  return [BROKER_PORT, CONTROLLER_PORT].flatMap((port) => [
    `-A INPUT -s ${other} -p tcp --sport ${port} -j DROP`,
    `-A OUTPUT -d ${other} -p tcp --dport ${port} -j DROP`,
  ])
}

/** What a cut has done to one client. A pause is the longest of any partition. */
export interface Harm {
  readonly writePauseMs: number
  readonly readPauseMs: number
  readonly duplicates: number
  readonly lost: number
  readonly failures: number
}

export function worseThanKafka(own: Harm, kafka: Harm): string[] {
  const limits: Harm = {
    writePauseMs: Math.min(kafka.writePauseMs + ISR_CHECK_MS, PAUSE_MS_MAX),
    readPauseMs: Math.min(kafka.readPauseMs + ISR_CHECK_MS, PAUSE_MS_MAX),
    duplicates: kafka.duplicates + MORE_DUPLICATES_MAX,
    lost: 0,
    failures: kafka.failures,
  }
  return (Object.keys(limits) as (keyof Harm)[])
    .filter((name) => own[name] > limits[name])
    .map((name) => `${name} is ${own[name]}, on Kafka ${kafka[name]}, and may be ${limits[name]}`)
}
