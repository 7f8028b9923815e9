// dd-trace instruments the class that this file exports. New Relic rewrites the constructor of a class with kafkajs's name for it.
if (!process.getBuiltinModule)
  throw new Error(`Ottla needs Node 26.9 or later, but this is Node ${process.versions.node}`)

const { Kafka } = require('../dist/index.cjs')

module.exports = class Client extends Kafka {
  // biome-ignore lint/complexity/noUselessConstructor: New Relic needs a constructor to rewrite.
  constructor(config) {
    super(config)
  }
}
