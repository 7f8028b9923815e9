/**
 * Simulates a week of commits each minute, and prints the peak numbers of files, manifests and snapshots on each day.
 */
import { simulateWeek } from '@ottla/tables/testing/week.ts'

const MINUTES_PER_DAY = 1_440

console.table(await simulateWeek(MINUTES_PER_DAY))
