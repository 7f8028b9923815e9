/**
 * What each feature costs at ten times a usual size, through the client, the command line and HTTP. The figures are
 * ratios of CPU time and of memory, so a busy machine disturbs them little. growth/ defines and measures the steps.
 */
import { SCENARIOS } from '../growth/scenarios.ts'
import { type Cost, idleCosts, Trial } from '../growth/trial.ts'
import type { Row, Sample } from '../row.ts'
import { type Field, ownBrokers } from '../systems/field.ts'

const FACTOR = 10
/** Smaller costs are mostly noise, so they count as these. */
const CPU_MS_MIN = 100
const MEGABYTES_MIN = 32
const SETTINGS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:ANONYMOUS',
  'offsets.topic.num.partitions': '3',
  'share.coordinator.state.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
}

export function growthRows({ bench, ottla }: Field): Row[] {
  return SCENARIOS.map(({ title, size, run }) => ({
    name: `growth: ${title}`,
    warmUp: 'none',
    roundsMax: 1,
    contenders: ownBrokers([ottla], async () => async () => {
      await using broker = await ottla.start({ settings: SETTINGS })
      const site = { bench, broker, command: await ottla.install() }
      const idle = await bench.once('idle tools', () => idleCosts(site))
      const costsAt = async (count: number): Promise<ReadonlyMap<string, Cost>> => {
        const trial = new Trial({ ...site, idle }, count)
        await run(trial)
        return trial.costs
      }
      const usual = bench.count(size)
      // Without a warm-up, the usual size would pay for the compilation, and so hide a steep growth.
      await costsAt(usual)
      return ratiosOf(await costsAt(usual), await costsAt(FACTOR * usual))
    }),
  }))
}

function ratiosOf(usual: ReadonlyMap<string, Cost>, large: ReadonlyMap<string, Cost>): Sample {
  const figures = [...large].flatMap(([step, { cpuMs, megabytes }]) => {
    const before = usual.get(step)!
    return [
      [`${step}: CPU ms`, cpuMs],
      [`${step}: CPU ×`, Math.max(CPU_MS_MIN, cpuMs) / Math.max(CPU_MS_MIN, before.cpuMs)],
      [`${step}: memory ×`, Math.max(MEGABYTES_MIN, megabytes) / Math.max(MEGABYTES_MIN, before.megabytes)],
    ]
  })
  return Object.fromEntries(figures)
}
