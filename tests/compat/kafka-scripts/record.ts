/** Runs commands.ts with Kafka's own tools, and writes their output and exit codes to recorded.json. */
import { writeFileSync } from 'node:fs'
import type { KafkaTool } from '../tools/kafka-tools.ts'
import { ToolRunner } from '../tools/tool-runner.ts'
import { runCommands } from './commands.ts'

using runner = await ToolRunner.start()
const outcomes = await runCommands(async (script, { args, input }) => {
  const result = await runner.run(script as KafkaTool, args, { input })
  console.log(`${script} ${args.join(' ')}: ${result.code} ${JSON.stringify(result.stderr.slice(0, 160))}`)
  return result
})
writeFileSync(new URL('recorded.json', import.meta.url), `${JSON.stringify(outcomes, null, 2)}\n`)
