/**
 * The paths of the two files of a metadata copy (`copy-files.ts`). A standalone broker checks for them without loading
 * their code.
 */
export function copyPathsIn(directory: string): string[] {
  return [`${directory}/.ottla_metadata_0`, `${directory}/.ottla_metadata_1`]
}
