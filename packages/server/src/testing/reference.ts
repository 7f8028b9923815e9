/** The tables from which `npm run reference` writes its pages. Product code cannot import this file. */

export { BALANCER_METRICS } from '../host/balancer-host.ts'
export { HEALTH_METRICS } from '../host/health-monitor.ts'
export { HOST_METRICS } from '../host/service-thread.ts'
export { SERVICES, type ServiceEntry } from '../services.ts'
export { START_HELP, START_OPTIONS } from '../start-arguments.ts'
