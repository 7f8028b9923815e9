/**
 * `npm run interop -- tools [NAME…] [--transcript FILE]` runs each action of Kafka's tools on three brokers of Apache
 * Kafka and of Ottla, and fails on a difference that the action does not list. It then checks Ottla's files with those
 * tools. Only parts whose names contain a NAME run. See tests/README.md for the requirements.
 */
import { parseArgs } from 'node:util'
import { KAFKA_VERSION } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { type Named, runParts } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { Step } from '../../support/transcript.ts'
import type { ComparedAction } from './action.ts'
import { ACTIONS } from './actions.ts'
import { TOOL_CHECKS } from './checks.ts'
import { startKafka, startOttla } from './clusters.ts'
import { problemsOf } from './comparison.ts'
import { Side } from './side.ts'
import type { ToolCheck } from './tool-check.ts'
import { ToolRunner } from './tool-runner.ts'
import { ToolSession } from './tool-session.ts'

const { values, positionals } = parseArgs({ allowPositionals: true, options: { transcript: { type: 'string' } } })

// Each process and directory has a listener that removes it at the exit.
process.setMaxListeners(100)
using runner = await ToolRunner.start()
await using stack = new AsyncDisposableStack()
const clusters = stack.use(new AsyncDisposableStack())
let sides: Promise<Side[]> | null = null
let session: Promise<ToolSession> | null = null

const compared = ACTIONS.flatMap((action) => ('run' in action ? [comparisonPart(action)] : []))
await runParts([...compared, ...TOOL_CHECKS.map(checkPart)], {
  wanted: positionals,
  transcript: {
    path: values.transcript,
    title: "Kafka's tools against Ottla",
    facts: [`Apache Kafka and its tools ${KAFKA_VERSION}`, 'three brokers of each, with TLS, SCRAM and ACLs'],
  },
})

async function openSides(): Promise<Side[]> {
  const opened: Side[] = []
  for (const start of [startOttla, startKafka]) {
    const ca = clusters.use(await CertificateAuthority.make())
    opened.push(clusters.use(await Side.open(clusters.use(await start(ca)), { runner, ca })))
  }
  return opened
}

function comparisonPart({ script, action, run, differences }: ComparedAction): Named {
  return {
    name: `${script} ${action.replaceAll('`', '')}`.trim(),
    async run(steps) {
      sides ??= openSides()
      const [ottla, kafka] = await Promise.all((await sides).map((side) => side.record(run)))
      steps.push(...kafka!.steps, ...ottla!.steps)
      const found = problemsOf({ kafka: kafka!.printed, ottla: ottla!.printed }, differences)
      const problems = [...kafka!.problems, ...ottla!.problems, ...found]
      if (problems.length > 0) throw new Error(`\n${problems.join('\n')}`)
      return differences.length === 0 ? 'equal' : 'differs as listed'
    },
  }
}

async function openSession(): Promise<ToolSession> {
  await clusters.disposeAsync()
  const directory = stack.use(new TempDirectory('tools'))
  const dataDir = directory.of('data')
  return new ToolSession({ runner, address: stack.use(await BrokerProcess.start({ dataDir })), dataDir, directory })
}

function checkPart({ name, run }: ToolCheck): Named {
  return {
    name: `one broker: ${name}`,
    async run(steps: Step[]) {
      session ??= openSession()
      await run(new ToolSession({ ...(await session), steps }))
    },
  }
}
