/** The version of Ottla, as in package.json. */
export const VERSION = '2.1.0-dev'
