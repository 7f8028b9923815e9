/** The list of all simulation scenarios. Importing this file loads the broker. */

import { BALANCER_SCENARIO } from '../balancer/balancer-scenario.ts'
import { CLUSTER_SCENARIOS } from '../cluster-scenarios.ts'
import { CONSUMER_SCENARIO } from '../consumers/consumer-scenario.ts'
import { GROWTH_SCENARIO } from '../consumers/growth-scenario.ts'
import { COPY_SCENARIO } from '../copy-scenario.ts'
import { LASTING_CUTS_SCENARIO } from '../cuts/lasting-cuts-scenario.ts'
import { DISKS_SCENARIO } from '../disks/disks-scenario.ts'
import { KILLS_SCENARIO } from '../kills-scenario.ts'
import { LOG_SCENARIO } from '../log-scenario.ts'
import { MISSING_FILES_SCENARIO } from '../mistakes/missing-files-scenario.ts'
import { MISSING_SEGMENTS_SCENARIO } from '../mistakes/missing-segments-scenario.ts'
import { MISTAKES_SCENARIO } from '../mistakes/mistakes-scenario.ts'
import { TIME_OFF_SCENARIO } from '../mistakes/time-off-scenario.ts'
import { WRONG_CLOCK_SCENARIO } from '../mistakes/wrong-clock-scenario.ts'
import { QUEUE_SCENARIO } from '../queues/queue-scenario.ts'
import { SLOW_READERS_SCENARIO } from '../ranges/slow-readers-scenario.ts'
import { RESTORE_SCENARIO } from '../restore-scenario.ts'
import { SAFEGUARDS_SCENARIO } from '../safeguards/safeguards-scenario.ts'
import { STALE_SETTINGS_SCENARIO } from '../safeguards/stale-settings-scenario.ts'
import { SITE_OUTAGE_SCENARIO } from '../site-outage-scenario.ts'
import { STRAYS_SCENARIO } from '../strays-scenario.ts'
import { STREAMS_SCENARIO } from '../streams/streams-scenario.ts'
import { RESTORES_SCENARIO, SWEEPS_SCENARIO, TIERED_SCENARIO } from '../tiered/tiered-scenario.ts'
import type { Scenario } from './scenario.ts'

export const SCENARIOS: readonly Scenario[] = [
  ...CLUSTER_SCENARIOS,
  TIERED_SCENARIO,
  SWEEPS_SCENARIO,
  RESTORES_SCENARIO,
  QUEUE_SCENARIO,
  LOG_SCENARIO,
  KILLS_SCENARIO,
  SITE_OUTAGE_SCENARIO,
  LASTING_CUTS_SCENARIO,
  COPY_SCENARIO,
  SAFEGUARDS_SCENARIO,
  STALE_SETTINGS_SCENARIO,
  SLOW_READERS_SCENARIO,
  RESTORE_SCENARIO,
  STRAYS_SCENARIO,
  DISKS_SCENARIO,
  MISTAKES_SCENARIO,
  TIME_OFF_SCENARIO,
  WRONG_CLOCK_SCENARIO,
  MISSING_SEGMENTS_SCENARIO,
  MISSING_FILES_SCENARIO,
  CONSUMER_SCENARIO,
  GROWTH_SCENARIO,
  STREAMS_SCENARIO,
  BALANCER_SCENARIO,
]
