'use strict'

try {
  module.exports = require('../../../dist/nestjs.cjs')
} catch (error) {
  throw require('./unbuilt.cjs').explained(error)
}
