/**
 * The entry point of the process that node-gssapi.ts starts. It runs one call at a time, and exits when its parent
 * disconnects.
 */
import { errorMessageOf } from '../thrown.ts'
import { type GssapiCalls, GssapiError } from './gssapi.ts'
import { loadMitLibrary } from './mit-library.ts'
import type { CallMessage, ResultMessage } from './node-gssapi.ts'

// A terminal or systemd signals all processes at once, but a broker's graceful shutdown may still have to authenticate.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {})
serve()

function serve(): void {
  let library: GssapiCalls | undefined
  const resultOf = ({ name, input }: CallMessage): ResultMessage => {
    try {
      library ??= loadMitLibrary()
      return { output: library[name](input as never) }
    } catch (error) {
      const { isTransient = false, hint } = error instanceof GssapiError ? error : {}
      return { failure: { message: errorMessageOf(error), isTransient, hint } }
    }
  }
  process.on('message', (call: CallMessage) => process.send!(resultOf(call), undefined, undefined, () => {}))
}
