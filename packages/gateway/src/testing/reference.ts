/** Exports the definitions from which the reference documentation is generated. */
export { ROUTES } from '../routes.ts'
export { RECORD_VALUES_MAX } from '../write/request-records.ts'
