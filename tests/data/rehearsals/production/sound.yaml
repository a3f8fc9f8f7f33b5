lingers: true
