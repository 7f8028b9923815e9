/**
 * Preloaded on Linux, adds two rules of Windows, of which Wine lacks the first: a directory that contains an open file cannot be renamed,
 * and an open file cannot be replaced.
 */
'use strict'

const fs = require('node:fs')
const { resolve } = require('node:path')

function openFiles() {
  return fs.readdirSync('/proc/self/fd').flatMap((fd) => {
    try {
      return fs.readlinkSync(`/proc/self/fd/${fd}`)
    } catch {
      // The descriptor was closed after the listing.
      return []
    }
  })
}

function errorOf(from, to) {
  const open = openFiles().find((path) => path.startsWith(`${resolve(from)}/`) || path === resolve(to))
  return open === undefined ? null : Object.assign(new Error(`EPERM: ${open} is open`), { code: 'EPERM' })
}

const { rename, renameSync } = fs
fs.renameSync = (from, to) => {
  const error = errorOf(from, to)
  if (error !== null) throw error
  renameSync(from, to)
}
fs.rename = (from, to, done) => {
  const error = errorOf(from, to)
  if (error === null) rename(from, to, done)
  else process.nextTick(done, error)
}
