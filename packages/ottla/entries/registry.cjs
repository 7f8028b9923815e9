'use strict'

try {
  module.exports = require('../../../dist/registry.cjs')
} catch (error) {
  throw require('./unbuilt.cjs').explained(error)
}
