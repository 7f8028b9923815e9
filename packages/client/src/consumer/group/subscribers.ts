/**
 * Indexes which members subscribe to which topic. In groups with thousands of topics, most members have identical
 * subscriptions, so each distinct subscription is stored and searched once. This module has no side effects.
 */
import { getOrInsert } from '@ottla/base'

interface Subscriber {
  readonly topics: readonly string[]
}

/** A set of members that subscribe to the same list of topics. */
interface Kind {
  readonly list: readonly string[]
  readonly topics: ReadonlySet<string>
}

export class Subscribers<Member extends Subscriber> {
  readonly #members: readonly Member[]
  readonly #kinds: Kind[] = []
  /** The index of each member's subscription set (`Kind`). */
  readonly #kindOf = new Map<Member, number>()
  /** For each topic, the indexes of the subscription sets that include it, in ascending order. */
  readonly #kindsOf = new Map<string, number[]>()
  /** Member lists, keyed by the indexes of their subscription sets. */
  readonly #lists = new Map<string, readonly Member[]>()

  constructor(members: readonly Member[]) {
    this.#members = members
    for (const member of members) this.#kindOf.set(member, this.#find(member.topics) ?? this.#add(member.topics))
  }

  /** Returns the subscribers of the topic, in member order. Topics with the same subscribers share the same array. */
  of(topic: string): readonly Member[] {
    const kinds = this.#kindsOf.get(topic) ?? []
    return getOrInsert(this.#lists, kinds.join(), () => {
      const wanted = new Set(kinds)
      return this.#members.filter((member) => wanted.has(this.#kindOf.get(member)!))
    })
  }

  has(member: Member, topic: string): boolean {
    return this.#kinds[this.#kindOf.get(member)!]!.topics.has(topic)
  }

  #find(list: readonly string[]): number | null {
    const index = this.#kinds.findIndex((kind) => {
      return kind.list.length === list.length && kind.list.every((topic, i) => topic === list[i])
    })
    return index < 0 ? null : index
  }

  #add(list: readonly string[]): number {
    const topics = new Set(list)
    const index = this.#kinds.push({ list, topics }) - 1
    for (const topic of topics) getOrInsert(this.#kindsOf, topic, () => []).push(index)
    return index
  }
}
