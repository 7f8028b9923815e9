/** What the generated reference needs. */
export { ROUTES } from '../routes.ts'
