/** Like runbooks.test.ts, for the pages that start from an earlier release. */
import { RUNBOOKS_WITH_RELEASES, testRunbooks } from './runbooks.ts'

await testRunbooks(RUNBOOKS_WITH_RELEASES)
