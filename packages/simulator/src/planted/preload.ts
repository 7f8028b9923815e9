/** Plants a bug in the process of a test file: `node --import ./preload.ts?bug=NAME --test FILE`. */
import { assert } from '@ottla/base'
import { PLANTED_BUGS } from './bugs.ts'
import { plant } from './plant.ts'

plant(bugOf(new URL(import.meta.url)))

function bugOf({ searchParams }: URL) {
  const bug = PLANTED_BUGS.find(({ name }) => name === searchParams.get('bug'))
  assert(bug !== undefined, 'The query parameter "bug" must name a planted bug')
  return bug
}
