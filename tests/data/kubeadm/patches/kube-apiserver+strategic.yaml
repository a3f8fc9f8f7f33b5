metadata: {annotations: {team: shop}}
