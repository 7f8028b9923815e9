/**
 * Runs a file of patterns/. Each follows a pattern of public Compose files for Kafka, and has its expected outcome in
 * `x-expect`.
 */
import assert from 'node:assert/strict'
import { chmodSync, readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { TempDirectory } from '../../support/temp-directory.ts'
import { type Engine, Project } from './project.ts'

interface Expectation {
  /** Default: kafka:9092. */
  readonly bootstrap?: string
  /** The topics that the file creates, each with three partitions. */
  readonly topics?: readonly string[]
  /** Whether clients need the container's /client.properties. */
  readonly isSecured?: boolean
  /** Whether the records outlast the container. */
  readonly persists?: boolean
  /** A part of the message with which the broker does not start, and the variables with which it does. */
  readonly refusal?: string
  readonly remedy?: Readonly<Record<string, string>>
}

export async function runPattern(engine: Engine, path: string): Promise<string> {
  const file = parse(readFileSync(path, 'utf8'))
  const { bootstrap = 'kafka:9092', topics = [], isSecured, persists, refusal, remedy }: Expectation = file['x-expect']
  // The public files mount their scripts and settings from the host.
  using mounted = new TempDirectory('mounted')
  for (const [name, { content }] of Object.entries<{ content: string }>(file.configs ?? {})) {
    file.configs[name] = { file: mounted.write(name, [content]) }
    chmodSync(mounted.of(name), 0o644)
  }
  await using project = new Project(engine, file)
  if (refusal !== undefined) {
    assert.deepEqual(await project.up(), { kafka: 2 })
    assert.match(await project.logs(), new RegExp(refusal))
    if (remedy === undefined) return 'refused, with a remedy'
    Object.assign(file.services.kafka.environment, remedy)
  }
  await project.start()
  const access = `--bootstrap-server ${bootstrap}${isSecured ? ' --command-config /client.properties' : ''}`
  await project.until('the topics', async () => {
    const described = await project.exec(`kafka-topics ${access} --describe`)
    return topics.every((topic) => new RegExp(`^Topic: ${topic}\t.*PartitionCount: 3\t`, 'm').test(described))
  })
  await project.exec(`printf 'a\\nb\\n' | kafka-console-producer ${access} --topic probe`)
  if (isSecured) await project.exec(`! ottla topic list --bootstrap ${bootstrap}`)
  if (persists) {
    await project.removeContainers()
    await project.start()
  }
  const range = '--topic probe --partition 0 --offset earliest --max-messages 2'
  assert.equal(await project.exec(`kafka-console-consumer ${access} ${range}`), 'a\nb\n')
  return refusal === undefined ? 'healthy' : 'refused, and healthy with the remedy'
}
