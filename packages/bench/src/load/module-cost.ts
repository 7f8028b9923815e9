/**
 * Imports the modules in its first argument (a JSON list) one after another, then starts a broker on the directory in
 * its second argument. Prints one line of JSON with the cost of each step. Dependencies have to come before the modules
 * that import them, so that a module's cost excludes its dependencies.
 */
import { systemClock } from '@ottla/base/time'

const urls = JSON.parse(process.argv[2]!) as string[]
const bareBytes = process.memoryUsage.rss()
const modules: { url: string; ms: number; bytes: number }[] = []

async function measure<T>(url: string, step: () => Promise<T>): Promise<T> {
  const bytes = process.memoryUsage.rss()
  const startedMs = systemClock.monotonicMs()
  const result = await step()
  modules.push({ url, ms: systemClock.monotonicMs() - startedMs, bytes: process.memoryUsage.rss() - bytes })
  return result
}

for (const url of urls) await measure(url, () => import(url))
const { Broker } = await import('@ottla/broker')
const broker = await measure('Broker.start', () => Broker.start({ dataDirectory: process.argv[3]!, port: 0 }))
const residentBytes = process.memoryUsage.rss()
await broker[Symbol.asyncDispose]()
process.stdout.write(`${JSON.stringify({ bareBytes, modules, residentBytes })}\n`)
