/** Describes the problems of the cluster in the language of the page. */
import type { ClusterOverview, GroupProblem, Problem, ProblemCode } from '../api.ts'
import type { Texts } from './texts-en.ts'

export function problemText(
  { message, advice, code, values }: Problem | GroupProblem,
  t: Texts,
): { message: string; advice: string } {
  return t.problems[code]?.(values) ?? { message, advice }
}

/** The ids of brokers that the cluster no longer lists. */
export function missingBrokers(cluster: Pick<ClusterOverview, 'problems'>): number[] {
  return brokersOf(cluster, 'brokers-missing')
}

/** The ids of brokers that the cluster lists, but that do not respond. */
export function unresponsiveBrokers(cluster: Pick<ClusterOverview, 'problems'>): number[] {
  return brokersOf(cluster, 'brokers-silent')
}

function brokersOf({ problems }: Pick<ClusterOverview, 'problems'>, wanted: ProblemCode): number[] {
  return problems.flatMap(({ code, values }) => (code === wanted ? (values.broker?.split(', ') ?? []) : [])).map(Number)
}
