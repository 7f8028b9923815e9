/** The console service, which serves its API under `/api/v1` and its static files at all other paths. */
import { NodeDisk } from '@ottla/base/disk'
import { systemClock } from '@ottla/base/time'
import { fieldsIn, Masks, type SchemasTime } from '@ottla/insight/records'
import { HttpError, type Service, type ServiceContext } from '@ottla/service'
import { PageFiles } from './page-files.ts'
import { addApi } from './server/api/router.ts'
import { registrySource } from './server/registry-source.ts'
import { SharedChanges } from './server/shared-changes.ts'

export const service: Service = consoleService()

/** Creates the console service. `time` lets tests replace the clock of the registry's timeouts and a resend's steps. */
export function consoleService(time?: SchemasTime): Service {
  return ({ routes, settings, traffic }) => {
    const masks = Masks.of({ hidden: fieldsIn(settings, 'masked.fields'), shown: fieldsIn(settings, 'shown.fields') })
    const registryOf = registrySource(settings, { masks, time })
    addApi(routes, {
      registryOf,
      traffic,
      clock: time?.clock ?? systemClock,
      readOnly: settings.boolean('read.only'),
      changes: new SharedChanges(settings),
    })
    addPages(routes)
  }
}

function addPages(routes: ServiceContext['routes']): void {
  const files = new PageFiles(new NodeDisk())
  routes.all('*', (c) => {
    const { path, method } = c.req
    const file = files.find(path)
    if (file === null) return c.notFound()
    if (method !== 'GET') throw new HttpError(405, `${path} supports only GET`, { allow: ['GET', 'HEAD'] })
    const { contentType, etag, body, isMissing = false } = file
    const headers = { 'content-type': contentType, 'cache-control': 'no-cache' }
    if (isMissing) return c.body(body, 404, headers)
    // Match by substring, because a proxy that compresses the pages turns the ETag into a weak one: W/"…".
    const isCached = c.req.header('if-none-match')?.includes(etag) === true
    return isCached ? c.body(null, 304, { ...headers, etag }) : c.body(body, 200, { ...headers, etag })
  })
}
