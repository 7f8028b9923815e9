/** Exports the definitions from which the reference documentation is generated. */
export { ROUTES } from '../routes.ts'
