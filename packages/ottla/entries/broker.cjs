'use strict'

try {
  module.exports = require('../../../dist/broker.cjs')
} catch (error) {
  throw require('./unbuilt.cjs').explained(error)
}
