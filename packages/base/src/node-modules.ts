/**
 * Node modules that every broker needs at startup, loaded without `import`. An import evaluates all exports of a
 * module, which loads more of Node, such as readline and file streams: 4 MB that Ottla does not use.
 */
export const fs = process.getBuiltinModule('node:fs')
export const os = process.getBuiltinModule('node:os')
export const util = process.getBuiltinModule('node:util')
