/** Measures the time, the memory and the reads of a command. */
import { PYTHON, succeed } from '../../support/processes.ts'

/** Runs a command, and prints its peak memory and its I/O counters, which a parent inherits when it has waited. */
const MEASURE = `import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss, open('/proc/self/io').read(), file=sys.stderr)`

export async function measure(command: readonly string[]) {
  const startMs = performance.now()
  const { output, errors } = await succeed(PYTHON, ['-c', MEASURE, ...command], { timeoutMs: 300_000 })
  const seconds = (performance.now() - startMs) / 1000
  const [, peakKb, readBytes] = /(\d+) rchar: (\d+)/.exec(errors)!.map(Number)
  return { seconds, peakMb: Math.round(peakKb! / 1000), readBytes: readBytes!, output: output.toString() }
}
