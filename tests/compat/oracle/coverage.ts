/**
 * Reports how well the scenarios cover the rules in rules.json. `npm run measure -- oracle-coverage` prints the counts
 * for each API, and the rules without a scenario.
 */
import { readFileSync } from 'node:fs'
import { SCENARIOS, versionsOf } from './scenarios/index.ts'
import { WAITS_FOR } from './waits-for.ts'

/** How Apache Kafka 4.4 validates and responds to requests, by section. The id `4.12` is the twelfth rule of section 4. */
const SECTIONS: Record<string, Record<string, string>> = JSON.parse(
  readFileSync(new URL('./rules.json', import.meta.url), 'utf8'),
)
const rules = new Map(Object.values(SECTIONS).flatMap((section) => Object.entries(section)))
const covered = new Set(SCENARIOS.flatMap(({ covers }) => covers))

/** Returns the rule ids that a scenario refers to but rules.json does not define. */
export function unknownIds(): string[] {
  return [...covered].filter((id) => !rules.has(id))
}

/** Rules that no scenario covers. */
export function uncoveredIds(): string[] {
  return [...rules.keys()].filter((id) => !covered.has(id))
}

/** Rules that are listed in waits-for.ts, but are covered or do not exist. */
export function staleWaits(): string[] {
  const uncovered = new Set(uncoveredIds())
  return Object.keys(WAITS_FOR).filter((id) => !uncovered.has(id))
}

/** Each step of a scenario is compared in each version. A closed connection counts as a response. */
function numbersText(): string {
  const byApi = [...Map.groupBy(SCENARIOS, ({ api }) => api)].toSorted(([a], [b]) => a.key - b.key)
  return byApi
    .map(([{ name, versions }, scenarios]) => {
      const replies = scenarios.reduce((sum, one) => sum + one.steps.length * versionsOf(one).length, 0)
      return `${name} ${versions.join('–')}: ${scenarios.length} scenarios, ${replies} replies`
    })
    .join('\n')
}

if (import.meta.main) {
  const missing = uncoveredIds().map((id) => {
    const reason = WAITS_FOR[id]
    return `${id} ${rules.get(id)}${reason === undefined ? '' : ` [waits for ${reason}]`}`
  })
  const title = `${missing.length} of ${rules.size} rules have no scenario:`
  process.stdout.write([numbersText(), '', title, ...missing, ''].join('\n'))
}
