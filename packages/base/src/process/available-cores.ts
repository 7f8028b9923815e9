/** Reports how many CPU cores this process may use. Under `taskset` or a container's CPU quota, that is fewer than the machine has. */
import { availableParallelism } from 'node:os'

export function availableCores(): number {
  return availableParallelism()
}
