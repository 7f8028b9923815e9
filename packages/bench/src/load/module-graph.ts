/**
 * Starts a broker on the directory in its argument and stops it. Prints one line of JSON with every import: pairs of
 * the importing and the imported URL, in the order of loading.
 *
 * It imports no module of Ottla itself, because modules that are loaded before the import hook is registered would not
 * be recorded.
 */
import { registerHooks } from 'node:module'

const imports: (readonly [from: string, to: string])[] = []

registerHooks({
  resolve(specifier, context, next) {
    const resolved = next(specifier, context)
    imports.push([context.parentURL ?? '', resolved.url])
    return resolved
  },
})

const { Broker } = await import('@ottla/broker')
const broker = await Broker.start({ dataDirectory: process.argv[2]!, port: 0 })
await broker[Symbol.asyncDispose]()
process.stdout.write(`${JSON.stringify({ imports })}\n`)
