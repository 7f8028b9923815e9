/**
 * Knows the figures of thousands of groups by asking for some at a time: for those that somebody looks at or that are behind, and then
 * for the ones that nobody has asked for the longest time. So a look costs the same with any number of groups.
 */
import type { Client } from '@ottla/client/client.ts'
import type { GroupSummary, GroupsBehind } from '../views.ts'
import { FIGURES_MAX, figures, isJudged, withoutFigures } from './describe-groups.ts'
import type { GroupAccess } from './group-lag.ts'

const FURTHEST_SHOWN = 5
const FURTHEST_ASKED = 20
const UNKNOWN = { members: null, lag: null, lagSeconds: null, verdict: null }

export class KnownGroups {
  /** The ones that were asked for last are at the end. */
  #groups = new Map<string, GroupSummary>()

  /** Those that were not asked for yet have names and states only. */
  get all(): readonly GroupSummary[] {
    return [...this.#groups.values()]
  }

  /** Looks which groups there are. Their figures stay. */
  async list(client: Client, options: { signal?: AbortSignal } = {}): Promise<void> {
    const listed = new Map((await withoutFigures(client, options)).map((group) => [group.name, group]))
    const isNew = ({ name }: GroupSummary): boolean => !this.#groups.has(name)
    const known = this.all.flatMap((group) => {
      const now = listed.get(group.name)
      return now === undefined ? [] : [{ ...group, state: now.state }]
    })
    this.#groups = new Map([...[...listed.values()].filter(isNew), ...known].map((group) => [group.name, group]))
  }

  /** Asks for the figures of so many groups, of these at first. */
  async ask(access: GroupAccess, { first, count }: { first: readonly string[]; count: number }): Promise<void> {
    const wanted = first.filter((name) => this.#groups.has(name))
    const names = [...new Set([...wanted, ...this.#groups.keys()])].slice(0, count)
    const found = new Map((await figures(access, names)).map((group) => [group.name, group]))
    for (const name of names) {
      const last = this.#groups.get(name)
      // It was deleted meanwhile.
      if (last === undefined) continue
      this.#groups.delete(name)
      // What was known of a group that does not answer is old.
      this.#groups.set(name, found.get(name) ?? { ...last, ...UNKNOWN })
    }
  }

  /** Which groups do not keep up. */
  async look(access: GroupAccess): Promise<GroupsBehind> {
    await this.list(access.client)
    const late = this.#byLag().filter(({ lag }) => (lag ?? 0) > 0)
    await this.ask(access, { first: late.slice(0, FURTHEST_ASKED).map(({ name }) => name), count: FIGURES_MAX })
    const counted = this.#byLag().filter(isJudged)
    return {
      total: this.#groups.size,
      counted: counted.length,
      behind: counted.filter(({ verdict }) => verdict !== null && verdict !== 'fine').length,
      furthest: counted.slice(0, FURTHEST_SHOWN),
    }
  }

  #byLag(): GroupSummary[] {
    return this.all.toSorted((a, b) => (b.lag ?? 0) - (a.lag ?? 0))
  }
}
