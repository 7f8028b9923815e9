/** The node id suffix in `meta.properties` with which Ottla 0.1.0 marked a log directory that has a journal. */
export const FIRST_JOURNAL_RESERVATION = ' (first start the newer version of Ottla again, and stop it with SIGTERM)'
