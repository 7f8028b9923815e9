/** Starts Apache Kafka for the scenarios, with the settings of a profile and a temporary data directory. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { ApacheKafka, kafkaJars, TOOL_JVM } from '../../support/apache-kafka.ts'
import { JAVAC_OPTIONS } from '../../support/java-compiler.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { PROFILES, PROVIDER_KEYS, type ProfileName } from './profiles.ts'
import type { Target } from './run.ts'
import { warmUp } from './warm-up.ts'

const JVM = ['-Xmx512m', `-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=${PROVIDER_KEYS}`]
/** A metadata change becomes visible to other requests only a few milliseconds after its response. */
const PROPAGATION_MS = 120

/** The plug-in class of each profile. Its source is in this directory. */
const PLUG_INS: Readonly<Partial<Record<ProfileName, string>>> = {
  // Without this plugin, Kafka accepts no client metrics.
  telemetry: 'TelemetryExporter',
  tiered: 'DirectoryStorage',
}

/** Returns the directory of the compiled class. */
async function compiled(plugIn: string, directory: TempDirectory): Promise<string> {
  const classes = directory.of('classes')
  const source = join(import.meta.dirname, `${plugIn}.java`)
  await succeed('javac', [...JAVAC_OPTIONS, '-cp', join(await kafkaJars(), '*'), '-d', classes, source])
  return classes
}

function plugInSettings(profile: ProfileName, directory: TempDirectory): Readonly<Record<string, string>> {
  if (profile === 'telemetry') return { 'metric.reporters': 'TelemetryExporter' }
  if (profile !== 'tiered') return {}
  const remote = directory.of('remote')
  mkdirSync(remote)
  return {
    'remote.log.storage.manager.class.name': 'DirectoryStorage',
    'rsm.config.directory': remote,
    'remote.log.metadata.manager.listener.name': 'PLAINTEXT',
    'rlmm.config.remote.log.metadata.topic.replication.factor': '1',
    'rlmm.config.remote.log.metadata.topic.num.partitions': '1',
  }
}

/** An earlier version of Kafka. */
export interface OlderKafka {
  readonly jars: string
  readonly warmUp: typeof warmUp
}

export class Kafka implements AsyncDisposable {
  readonly #broker: ApacheKafka
  readonly #directory: TempDirectory
  readonly target: Target

  static async start(profile: ProfileName, older?: OlderKafka): Promise<Kafka> {
    const directory = new TempDirectory('oracle')
    const hasSasl = profile === 'logins'
    const plugIn = PLUG_INS[profile]
    const broker = await ApacheKafka.start({
      directory: directory.path,
      settings: { ...PROFILES[profile], ...plugInSettings(profile, directory) },
      ...(plugIn !== undefined && { classes: await compiled(plugIn, directory) }),
      jvm: older === undefined ? JVM : [...TOOL_JVM, ...JVM],
      ...(older && { jars: older.jars }),
      ...(hasSasl && { moreListener: 'LOGIN' }),
    })
    const kafka = new Kafka(broker, directory, hasSasl ? broker.morePort : broker.port)
    if (!hasSasl) await (older?.warmUp ?? warmUp)(kafka.target, profile)
    return kafka
  }

  private constructor(broker: ApacheKafka, directory: TempDirectory, port: number) {
    this.#broker = broker
    this.#directory = directory
    const { host, controllerPort, dataDirectory } = broker
    const places = [
      [`:${port}`, ':<port>'],
      [`:${controllerPort}`, ':<port>'],
      [dataDirectory, '<dir>'],
    ] as const
    this.target = { host, port, propagationMs: PROPAGATION_MS, places }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#broker.kill()
    this.#directory[Symbol.dispose]()
  }
}
