/** The version of Ottla, as in package.json. */
export const VERSION = '1.2.0-dev'
