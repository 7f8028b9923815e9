/** An error for a wrong option, file or user. Its code decides the command's exit code. */
export class SetupError extends Error {
  override readonly name = 'SetupError'
  readonly code: 'invalid' | 'missing-file' | 'existing-file' | 'not-root'

  constructor(message: string, code: SetupError['code'] = 'invalid') {
    super(message)
    this.code = code
  }
}
