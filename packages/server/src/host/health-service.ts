/** The judgement of `ottla top` as a service. No path leads to it: only health-monitor.ts calls its routes. */
import { ClusterMemory, readCluster } from '@ottla/insight/cluster'
import { judgeGroups } from '@ottla/insight/groups'
import type { Service } from '@ottla/service'

export const service: Service = ({ routes, ownClient }) => {
  const memory = new ClusterMemory()
  routes.get('/groups', async (c) =>
    c.json(await judgeGroups({ client: await ownClient(), memory }, c.req.queries('name')!)),
  )
  routes.get('/problems', async (c) => c.json((await readCluster({ client: await ownClient(), memory })).problems))
}
