/** The tables from which `npm run reference` writes its pages. Product code cannot import this file. */
export { API, ROUTES } from '../server/api/router.ts'
