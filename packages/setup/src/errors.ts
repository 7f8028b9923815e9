/** The errors of the set-up. Their names decide the command's exit code. */

/** Thrown if an option or a file of the operator is wrong. */
export class SetupInputError extends Error {
  override readonly name = 'SetupInputError'
}

/** Thrown if a file that an option names does not exist. */
export class MissingFileError extends Error {
  override readonly name = 'MissingFileError'
}
