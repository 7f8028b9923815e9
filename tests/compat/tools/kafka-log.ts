/**
 * Makes Apache Kafka write a log file. The Maven jars have a logging facade without a backend, so a backend is fetched,
 * prepended to the class path, and configured to write to a file. Also extracts warnings and errors from that log.
 */
import { existsSync, mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { kafkaJars } from '../../support/apache-kafka.ts'
import { succeed } from '../../support/processes.ts'

const LOGGER = 'slf4j-simple'
const FETCH_MS_MAX = 300_000

/** The JVM options that make Kafka write its log to this file. */
export async function loggerArgs(path: string): Promise<string[]> {
  const jars = await kafkaJars()
  const api = join(jars, 'slf4j-api-1.7.36.jar')
  return [
    `-Xbootclasspath/a:${api}:${await loggerJar(join(dirname(jars), 'logger'))}`,
    '-Dorg.slf4j.simpleLogger.defaultLogLevel=info',
    `-Dorg.slf4j.simpleLogger.logFile=${path}`,
  ]
}

/** Lines of level WARN and above that concern a topic's log, or log loading. */
export function complaints(log: string, topic: string): string[] {
  const about = new RegExp(`${topic}|snapshot|index|segment|recover|LogManager|LogLoader|UnifiedLog`, 'i')
  return log.split('\n').filter((line) => /^\[[^\]]*\] (WARN|ERROR) /.test(line) && about.test(line))
}

async function loggerJar(folder: string): Promise<string> {
  const jar = join(folder, `${LOGGER}-1.7.36.jar`)
  if (existsSync(jar)) return jar
  mkdirSync(folder, { recursive: true })
  const args = ['-q', '-B', 'dependency:copy', `-Dartifact=org.slf4j:${LOGGER}:1.7.36`, `-DoutputDirectory=${folder}`]
  await succeed('mvn', args, { timeoutMs: FETCH_MS_MAX })
  return jar
}
