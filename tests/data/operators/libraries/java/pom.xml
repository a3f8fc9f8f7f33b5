<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>kubedrill</groupId><artifactId>mirror</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>${group}</groupId><artifactId>${artifact}</artifactId><version>${release}</version></dependency>
  </dependencies>
</project>
